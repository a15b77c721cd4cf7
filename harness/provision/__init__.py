"""Check and install what the host needs: Docker, images, Java and client libraries."""
