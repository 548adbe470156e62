"""A real S3-compatible server on loopback: SeaweedFS, whose program `weed` must be on PATH."""

import json
import os
import socket
from pathlib import Path
from typing import Any, Self

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from testing.daemon import Certificate, free_port
from testing.program import Program, ProgramError
from testing.waiting import wait_until

# Access keys, each with its secret key and its permissions.
WRITER, READER = ("writer", "writer-secret"), ("reader", "reader-secret")
ACTIONS = {WRITER: ["Admin", "Read", "Write", "List"], READER: ["Read", "List"]}
SERVICES = "master", "volume", "filer", "s3"


class S3Server(Program):
    """SeaweedFS in one process. Its data and its ports outlast a restart."""

    def __init__(self, directory: Path, certificate: Certificate | None = None) -> None:
        """With a *certificate*, also serve TLS at `tls_url`."""
        super().__init__(directory)
        self._certificate = certificate
        names = [f"{service}.port{kind}" for service in SERVICES for kind in ("", ".grpc")]
        self._ports = {name: free_port() for name in [*names, "s3.port.https"]}
        self.port = self._ports["s3.port"]
        # With a host name, a client that put the bucket into the host would fail.
        self.url = f"http://localhost:{self.port}"
        self.tls_url = f"https://localhost:{self._ports['s3.port.https']}"
        self.client: Any = boto3.client(
            "s3",
            endpoint_url=self.url,
            region_name="us-east-1",
            aws_access_key_id=WRITER[0],
            aws_secret_access_key=WRITER[1],
            config=Config(retries={"total_max_attempts": 1}, defaults_mode="legacy"),
        )

    @property
    def variables(self) -> dict[str, str]:
        """The settings with which AWS libraries use this server, and contact nothing else."""
        return {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "AWS_ACCESS_KEY_ID": WRITER[0],
            "AWS_SECRET_ACCESS_KEY": WRITER[1],
        }

    def start(self) -> None:
        """Start the server, and wait until it stores and returns objects."""
        identities = [
            {"name": key, "credentials": [{"accessKey": key, "secretKey": secret}], "actions": may}
            for (key, secret), may in ACTIONS.items()
        ]
        (config := self.directory / "s3.json").write_text(json.dumps({"identities": identities}))
        (self.directory / "data").mkdir(exist_ok=True)
        flags = {
            **self._ports,
            **{"ip": "127.0.0.1", "ip.bind": "127.0.0.1", "master.telemetry": "false"},
            **{"dir": "data", "filer.localSocket": "filer.sock", "s3.localSocket": "s3.sock"},
            **{"s3": "true", "s3.config": config, "s3.port.iceberg": 0},
            **{"master.volumeSizeLimitMB": 1024, "volume.max": 1000, "volume.minFreeSpace": 0},
            **{"master.raftHashicorp": "true", "master.electionTimeout": "1s"},  # for a quick start
        }
        if self._certificate is None:
            del flags["s3.port.https"]
        else:
            flags["s3.cert.file"] = self._certificate.certificate_path
            flags["s3.key.file"] = self._certificate.key_path
        words = (f"-{name}={value}" for name, value in flags.items())
        # By default it creates seven volumes at once, which delays writes for 15 s after a start.
        variables = {"HOME": str(self.directory), "WEED_MASTER_VOLUME_GROWTH_COPY_1": "1"}
        self.run(["weed", "server", *words], self.directory, **variables)
        wait_until(self._is_serving, lambda: f"SeaweedFS to start:\n{self.stderr[-2000:]}")

    def _is_serving(self) -> bool:
        if not self.is_running():
            raise ProgramError(f"SeaweedFS has exited:\n{self.stderr[-2000:]}")
        try:
            socket.create_connection(("127.0.0.1", self.port)).close()
            if not self.client.list_buckets()["Buckets"]:
                self.client.create_bucket(Bucket="backups")
            self.client.put_object(Bucket="backups", Key="probe", Body=bytes(4096))
            self.client.get_object(Bucket="backups", Key="probe")["Body"].read()
        except (OSError, BotoCoreError, ClientError):
            return False
        return True

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.kill_9()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill_9()
        for service in SERVICES:  # no flag moves these sockets
            port = self._ports[f"{service}.port.grpc"]
            Path(f"/tmp/seaweedfs-{service}-grpc-{port}.sock").unlink(missing_ok=True)
