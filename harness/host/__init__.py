"""What any process may need of its machine: the cache folder and its CPU priority."""
