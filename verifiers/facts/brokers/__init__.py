"""What the brokers and controllers report about themselves, in their logs and thread dumps."""
