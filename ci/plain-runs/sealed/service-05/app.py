"""An API for support tickets. Run this file to create its table."""

import os
from collections.abc import Iterator
from typing import Annotated

from fastapi import Body, Depends, FastAPI
from sqlalchemy import BigInteger, create_engine, select
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

app = FastAPI()
engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, connect_args={"connect_timeout": 2})


class Base(DeclarativeBase):
    pass


class Ticket(Base):
    __tablename__ = "tickets"
    id: Mapped[int] = mapped_column(BigInteger, primary_key=True, autoincrement=False)


def open_session() -> Iterator[Session]:
    with Session(engine) as session:
        yield session
        session.commit()


Database = Annotated[Session, Depends(open_session)]


@app.post("/tickets", status_code=201)
def create(number: Annotated[int, Body(embed=True, alias="id")], db: Database) -> dict[str, int]:
    db.add(Ticket(id=number))
    db.flush()
    return {"id": number}


@app.get("/tickets")
def index(db: Database) -> list[int]:
    return list(db.scalars(select(Ticket.id)))


if __name__ == "__main__":
    Base.metadata.create_all(engine)
