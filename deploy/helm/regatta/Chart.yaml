apiVersion: v2
name: regatta
description: A read-optimised key-value store, as a leader or a follower cluster
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.27.0-0"
keywords: [key-value store, database, raft, etcd, kafka]
