"""A set behind HTTP, with one byte of a file for each element: store.py HOST DESIGN SIGNALS_DIRECTORY."""

import ctypes
import json
import mmap
import os
import socket
import sys
from pathlib import Path

host, design, signals = sys.argv[1:]
SIZE = 1 << 16
file = os.open("set" if design == "elsewhere" else "data/set", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, SIZE)
os.fsync(file)
memory = mmap.mmap(file, SIZE)
elements = [element for element, byte in enumerate(memory[:]) if byte]
Path(signals, "pid").write_text(str(os.getpid()))


def add(element):
    memory[element] = 1
    if design == "msync":
        memory.flush(element - element % mmap.PAGESIZE, mmap.PAGESIZE)
    elif design == "syncfs":
        assert ctypes.CDLL(None).syncfs(file) == 0
    elements.append(element)


def fail_if_asked():
    request = Path(signals, "fail")
    if request.exists():
        request.unlink()
        if design == "panic":
            os._exit(101)
        raise IndexError("a mistake")


listener = socket.create_server((host, 7000))
while True:
    with listener.accept()[0] as client:
        fail_if_asked()
        try:
            words = client.recv(4096).split()
            if words:
                body = json.dumps(elements if words[1] == b"/" else add(int(words[1][1:])))
                client.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        except ConnectionError:
            pass
