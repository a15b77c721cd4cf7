"""The specification of a cluster, and what each kind of cluster allows."""
