"""The messages of the RPC API, generated from `api/underpin/v1/underpin.proto`."""
