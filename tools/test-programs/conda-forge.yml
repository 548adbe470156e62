# The optional test programs that Debian lacks, or has only in an old version.
channels: [conda-forge]
dependencies:
  - actionlint=1.7
  - consul=1.7
  - docker-compose=5
  - grpcurl=1.9
  - kubernetes-client=1.34
  - kubernetes-helm=4
  - kubernetes-server=1.34
  - seaweedfs=4.18
  - shellcheck=0.11
  - traefik=3
