# A shop that keeps its stock in Redis. docs/own/scenarios.md finds out how it oversells an item.
services:
  db:
    image: redis:7
    command: [redis-server, --appendonly, "yes", --appendfsync, always]
    volumes:
      - stock:/data

  api:
    image: python:3.11
    command: [python3, /app/app.py]
    volumes:
      - ./app.py:/app/app.py:ro
    ports:
      - 127.0.0.1:8000:8000
    depends_on:
      - db
    init: true

volumes:
  stock:
