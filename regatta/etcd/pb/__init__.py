"""Messages generated from proto/regatta/etcd/pb."""
