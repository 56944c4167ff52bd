"""The three proxies, configured as alike as they can be."""

from dataclasses import dataclass
from pathlib import Path

from cases import Version

STRICT_SECONDS = 2
BODY_MAX = 1000


@dataclass
class Listener:
    port: int
    name: str
    is_http2: bool
    server_version: Version
    servers: list[str]

    @property
    def seconds(self) -> int:
        return STRICT_SECONDS if self.name == "strict" else 100


def underpin(program: str, folder: Path, listeners: list[Listener]) -> list[str]:
    text = ""
    for it in listeners:
        text += f"""
            [service.s{it.port}]
            servers = {it.servers}
            protocol = "{"http2" if it.server_version == "2" else "http1"}"
            timeout = {{ connect = "60s", answer = "{it.seconds}s", idle = "{it.seconds}s" }}
            [[http]]
            listen = "127.0.0.1:{it.port}"
            service = "s{it.port}"
            head-timeout = "{it.seconds}s"
            {f"body-max = {BODY_MAX}" if it.name == "strict" else ""}
        """
    (folder / "underpin.toml").write_text(text)
    return [program, "balance", "--config", str(folder / "underpin.toml")]


def nginx(folder: Path, listeners: list[Listener]) -> list[str]:
    """nginx speaks HTTP/2 with servers only through its gRPC module."""
    text = """
        daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {}
        http {
            access_log off; proxy_http_version 1.1; proxy_redirect off;
            proxy_buffering off; proxy_request_buffering off;
            map $http_upgrade $connection_upgrade { default upgrade; "" ""; }
    """
    for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]:
        text += f"{kind}_temp_path {kind};\n"
    for it in listeners:
        module, scheme = ("grpc", "grpc") if it.server_version == "2" else ("proxy", "http")
        text += f"""
            upstream s{it.port} {{ {" ".join(f"server {at};" for at in it.servers)} keepalive 4; }}
            server {{
                listen 127.0.0.1:{it.port} {"http2" if it.is_http2 else ""};
                client_header_timeout {it.seconds}s; client_body_timeout {it.seconds}s;
                client_max_body_size {BODY_MAX if it.name == "strict" else 0};
                location / {{
                    {module}_pass {scheme}://s{it.port};
                    {module}_read_timeout {it.seconds}s;
                    {module}_set_header Host $host;
                    {module}_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
                    proxy_set_header Upgrade $http_upgrade;
                    proxy_set_header Connection $connection_upgrade;
                }}
            }}
        """
    (folder / "nginx.conf").write_text(text + "}")
    return ["nginx", "-e", "stderr", "-p", str(folder), "-c", "nginx.conf"]


def haproxy(folder: Path, listeners: list[Listener]) -> list[str]:
    lines = ["global", "nbthread 1", "maxconn 100", "defaults", "mode http", "option forwardfor"]
    lines += ["timeout connect 60s", "retries 3", "option redispatch 1"]
    for it in listeners:
        lines += [f"listen s{it.port}", f"bind 127.0.0.1:{it.port}"]
        lines += [f"timeout {phase} {it.seconds}s" for phase in ["http-request", "server"]]
        lines.append(f"timeout client {it.seconds * 2}s")
        if it.name == "strict":
            too_large = f"req.hdr_val(content-length) gt {BODY_MAX}"
            lines.append(f"http-request deny deny_status 413 if {{ {too_large} }}")
        protocol = "proto h2" if it.server_version == "2" else ""
        lines += [f"server s{n} {at} {protocol}" for n, at in enumerate(it.servers)]
    (folder / "haproxy.cfg").write_text("\n".join(lines) + "\n")
    return ["haproxy", "-db", "-f", str(folder / "haproxy.cfg")]
