"""The gRPC services and the REST routes.

`service` defines what a service is. `router` passes gRPC calls to the handlers of the services, and
`rest` passes HTTP requests to the same handlers. `kv`, `maintenance`, `health` and `reflection` are
services.
"""
