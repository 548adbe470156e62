"""The daemon: listeners, services, authorization, the admin port, startup and shutdown."""
