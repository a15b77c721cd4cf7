"""Records a user's own confluent-kafka clients as an op history."""
