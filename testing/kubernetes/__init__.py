"""A Kubernetes cluster without a container engine, for the tests of the Helm chart.

The API server and the controllers are the real programs. The kubelet is a stand-in that runs each
container as a process of this checkout, in its own network, mount and PID namespaces.
"""
