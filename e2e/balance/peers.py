"""Servers that say who they are and whom they see, by TCP and UDP, and their clients.

    serve NAME ADDRESS           answers at port 7000; datagrams only at ADDRESS
    ask ADDRESS FROM tcp|udp N   N connections, from the port FROM upwards; a line for each
    hold ADDRESS FROM tcp|udp    asks, and again on the same connection when its input ends
"""

import socket
import socketserver
import sys
import threading

PORT = 7000


def serve(name: str, address: str) -> None:
    class Lines(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            while self.request.recv(1):
                self.request.sendall(f"{name} {self.client_address[0]}".encode())

    streams = socketserver.ThreadingTCPServer(("", PORT), Lines)
    threading.Thread(target=streams.serve_forever, daemon=True).start()
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind((address, PORT))
    print("is up", file=sys.stderr, flush=True)
    while True:
        _, client = datagrams.recvfrom(1)
        datagrams.sendto(f"{name} {client[0]}".encode(), client)


def connect(address: str, protocol: str, own_port: int) -> socket.socket:
    """From a port that was not used before, so that nothing is remembered of it."""
    client = socket.socket(type=socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM)
    client.settimeout(10)
    client.bind(("", own_port))
    client.connect((address, PORT))
    return client


def say(client: socket.socket) -> None:
    client.send(b"?")
    print(client.recv(100).decode(), flush=True)


def ask(address: str, first_port: str, protocol: str, count: str) -> None:
    for n in range(int(count)):
        with connect(address, protocol, int(first_port) + n) as client:
            say(client)


def hold(address: str, port: str, protocol: str) -> None:
    client = connect(address, protocol, int(port))
    say(client)
    sys.stdin.read()
    say(client)


if __name__ == "__main__":
    {"serve": serve, "ask": ask, "hold": hold}[sys.argv[1]](*sys.argv[2:])
