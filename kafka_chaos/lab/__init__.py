"""The API for scripting a claim and evaluating its run."""
