"""The proxy to which ports are redirected. One process serves all nodes of a cluster."""
