# The two ends of a link, for behaviour.py. roles.toml has the same on local nodes.
services:
  callee:
    image: stand-in/python
    command: python3 /plain_socket.py callee 7411 0.0.0.0
    volumes: ["./plain_socket.py:/plain_socket.py:ro"]
    expose: [7411]
    init: true
  caller:
    image: stand-in/python
    command: python3 /plain_socket.py caller 7412 0.0.0.0
    volumes: ["./plain_socket.py:/plain_socket.py:ro"]
    environment: { CALLEE: "callee:7411" }
    depends_on: [callee]
    expose: [7412]
    init: true
