"""Checks a node against its OpenAPI description with Schemathesis: `make fuzz-openapi`."""
