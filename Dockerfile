# docker build -t regatta .
# docker run -p 127.0.0.1:8443:8443 -p 127.0.0.1:8079:8079 -v regatta:/data regatta \
#   --api.address=http://:8443 --api.check-hosts
ARG PYTHON=3.15-slim-trixie

FROM python:$PYTHON AS build
RUN apt-get update && apt-get install -y --no-install-recommends gcc git libc6-dev make
WORKDIR /src
COPY . .
RUN make dist
RUN python3 -m venv /opt/regatta && \
    /opt/regatta/bin/pip install --no-cache-dir --require-hashes -r tools/requirements/image.txt && \
    /opt/regatta/bin/pip install --no-cache-dir --no-deps dist/regatta_kv-*.whl

FROM python:$PYTHON
COPY --from=build /opt/regatta /opt/regatta
# Helm charts start nodes with sh, but use bash-only syntax. OpenShift runs any user, in group 0.
RUN ln -sf bash /bin/sh && \
    useradd --uid 1000 --home-dir /data --shell /usr/sbin/nologin regatta && \
    install -d -o regatta -g root -m 770 /data
# Flags, other variables and configuration files all take precedence over REGATTA_DEFAULT_*.
# /dev/shm is writable even if the root file system is not.
ENV PATH=/opt/regatta/bin:$PATH \
    REGATTA_RAFT_NODE_HOST_DIR=/data/raft \
    REGATTA_RAFT_STATE_MACHINE_DIR=/data/tables \
    REGATTA_DEFAULT_REST_ADDRESS=http://:8079 \
    REGATTA_REST_HEALTH_SOCKET=/dev/shm/regatta-health.sock
USER 1000
WORKDIR /data
VOLUME /data
# API, Raft and admin (metrics) ports.
EXPOSE 8443 5012 8079
# A node may have to replay its log or receive snapshots first. The first success ends that period.
HEALTHCHECK --interval=10s --timeout=5s --start-period=1h \
    CMD ["/opt/regatta/bin/python", "-I", "-m", "regatta.cli.health_check"]
ENTRYPOINT ["regatta"]
