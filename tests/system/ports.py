"""Reserves TCP ports on loopback, in the same way as tests/lib/port.c.

A port that the kernel picks for a closed socket is free for every other caller too. These ports are
below the ephemeral range, and an abstract socket reserves each one until this process ends.
"""
import errno
import os
import socket

PORT_MIN, PORT_MAX = 20000, 32000
reservations = []


def free_port():
    """Returns a port that no other test gets, and that no other call in this process returns."""
    count = PORT_MAX - PORT_MIN
    for step in range(count):
        port = PORT_MIN + (os.getpid() * 37 + step) % count
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0tallyfs-test-port-{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError as error:
            reservation.close()
            if error.errno != errno.EADDRINUSE:
                raise
        else:
            reservations.append(reservation)
            return port
    raise RuntimeError("no free port")
