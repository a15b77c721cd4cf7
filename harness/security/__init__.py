"""The security settings of clients: properties files, JAAS, and key stores."""
