"""Lets nodes with numbered addresses, such as the pods of a StatefulSet, manage their membership.

A node without data never creates a cluster by itself, since it cannot tell a new installation from
a lost disk. It joins a cluster that it finds, or waits for `regatta replicas init`.
"""
