"""Python client for Underpin."""
