"""Prints pydantic.json: the schemas that Pydantic writes for these models, with values that fit and that do not.

pip install pydantic; python3 models.py >pydantic.json
"""
import json
from datetime import datetime, timedelta
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar
from uuid import UUID

import pydantic
from pydantic import BaseModel, ConfigDict, Field, JsonValue, RootModel, TypeAdapter, create_model

T = TypeVar("T")


class Card(BaseModel):
    kind: Literal["card", "debit"]
    last4: str = Field(pattern=r"^\d{4}$")


class Bank(BaseModel):
    kind: Literal["bank"] = "bank"
    iban: str


Method = Annotated[Card | Bank, Field(discriminator="kind")]


class Paid(BaseModel):
    method: Method
    fallback: Method | None = None
    first: Card


class BlackCat(BaseModel):
    pet: Literal["cat"]
    color: Literal["black"]


class WhiteCat(BaseModel):
    pet: Literal["cat"]
    color: Literal["white"]


class Dog(BaseModel):
    pet: Literal["dog"]


class Adopted(BaseModel):
    pet: Annotated[Annotated[BlackCat | WhiteCat, Field(discriminator="color")] | Dog, Field(discriminator="pet")]


class First(BaseModel):
    version: Literal[1]


class Second(BaseModel):
    version: Literal[2]
    note: str


class Versioned(RootModel[Annotated[First | Second, Field(discriminator="version")]]):
    pass


class Category(BaseModel):
    """A category, with those below it."""

    name: str
    parent: "Category | None" = None
    children: list["Category"] = []


class Status(str, Enum):
    OPEN = "open"
    PAID = "paid"


class Level(IntEnum):
    LOW = 1
    HIGH = 2


class Point(NamedTuple):
    x: float
    y: float = 0


class Page(BaseModel, Generic[T]):
    items: list[T]


class Größe(BaseModel):
    value: int = Field(gt=0)


class Placed(BaseModel):
    model_config = ConfigDict(extra="forbid")
    id: UUID
    at: datetime
    wait: timedelta
    total: Decimal
    status: Status = Field(Status.OPEN, description="Where it is")
    level: Level | None
    pair: tuple[int, str]
    rest: tuple[int, ...]
    nothing: tuple[()]
    point: Point
    tags: set[str]
    counts: dict[Status, int]
    page: Page[Größe]
    extra: JsonValue
    anything: Any


# Another model of the name Card, and members that are named as keywords.
Gift = create_model("Gift", card=(create_model("Card", points=(int, ...)), ...), nullable=(bool, ...),
                    definitions=(list[str], ...), discriminator=(str, ...))

card = {"kind": "debit", "last4": "1234"}
placed = {"id": str(UUID(int=1)), "at": "2030-01-01T00:00:00Z", "wait": "PT1H", "total": "9.50", "status": "paid",
          "level": None, "pair": [1, "a"], "rest": [1, 2], "nothing": [], "point": [1, 2], "tags": ["a"],
          "counts": {"open": 1}, "page": {"items": [{"value": 1}]}, "extra": {"a": [None]}, "anything": 1}
leaf = {"name": "b", "parent": None, "children": []}
gift = {"card": {"points": 1}, "nullable": True, "definitions": [], "discriminator": "a"}
CASES: dict[str, tuple[Any, list[Any], list[Any]]] = {
    "paid": (Paid, [{"method": card, "fallback": {"kind": "bank", "iban": "x"}, "first": card},
                    {"method": card, "fallback": None, "first": card}],
             [{"method": {"kind": "card", "iban": "x"}, "fallback": None, "first": card}]),
    "method": (Method, [card], [{"kind": "cash"}]),
    "adopted": (Adopted, [{"pet": {"pet": "cat", "color": "white"}}, {"pet": {"pet": "dog"}}],
                [{"pet": {"pet": "cat"}}]),
    "versioned": (Versioned, [{"version": 1}, {"version": 2, "note": ""}], [{"version": 2}]),
    "category": (Category, [{"name": "a", "parent": leaf, "children": [leaf]}], [{**leaf, "children": [{"name": 1}]}]),
    "placed": (Placed, [placed], [{**placed, "pair": ["a", 1]}, {**placed, "level": 3}, {**placed, "rest": ["a"]}]),
    "gift": (Gift, [gift], [{**gift, "card": card}]),
}

lines = []
for name, (model, right, wrong) in CASES.items():
    adapter = TypeAdapter(model)
    for value in right:
        adapter.validate_json(json.dumps(value))
    case = {"by": f"Pydantic {pydantic.VERSION}", "schema": adapter.json_schema(), "right": right, "wrong": wrong}
    lines.append(f'"{name}": {json.dumps(case)}')
print("{" + ",\n".join(lines) + "}")
