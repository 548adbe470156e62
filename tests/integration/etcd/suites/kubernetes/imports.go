// Package kubernetes pins the dependencies of the tests of Kubernetes' etcd layer.
//
// The tests are built unchanged, with `go test -c k8s.io/apiserver/pkg/storage/etcd3`. They start
// an embedded etcd for each case, so go.mod replaces etcd's server module by the one in server/.
package kubernetes

import (
	_ "k8s.io/apiserver/pkg/storage/etcd3"
	_ "k8s.io/apiserver/pkg/storage/etcd3/testserver"
)
