"""The operation with which a project's own migration installs Rowbell."""

from collections.abc import Mapping, Sequence
from typing import Any

from django.db import DatabaseError, router
from django.db.migrations.operations.base import Operation

from ..schema import install_sql

__all__ = ["InstallSchema"]


class InstallSchema(Operation):
    """Installs or upgrades the schema rowbell, unless the database has this package's version or a newer one.

    `roles=False` and `trust` are the flags --no-roles and --trust of `rowbell migrate`. Routers get `hints`.
    """

    migration_name_fragment = "install_rowbell"

    # No argument is keyword-only, because squashmigrations would drop it.
    def __init__(
        self, roles: bool = True, trust: Sequence[str] = (), hints: Mapping[str, object] | None = None
    ) -> None:
        if not isinstance(roles, bool):
            raise TypeError(f"rowbell: roles must be True or False, not {roles!r}")
        if not isinstance(trust, list | tuple) or not all(isinstance(role, str) and "," not in role for role in trust):
            raise TypeError(f'rowbell: trust must be a list of roles, such as ["deployer"], not {trust!r}')
        self.roles, self.trust, self.hints = roles, trust, hints or {}

    def describe(self) -> str:
        return "Install or upgrade Rowbell's schema"

    def state_forwards(self, app_label: str, state: Any) -> None:
        """Rowbell has no models."""

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        db = schema_editor.connection
        if db.vendor != "postgresql" or not router.allow_migrate(db.alias, app_label, **self.hints):
            return
        try:
            schema_editor.execute(install_sql(self.roles, self.trust), params=None)
        except DatabaseError as error:
            report = getattr(error.__cause__, "diag", None)
            if not report or not report.message_primary:
                raise
            # The server's context quotes a whole file of the schema, which would push the message off the screen.
            lines = [report.message_primary, report.message_detail, report.message_hint]
            if report.sqlstate == "P0001":  # the advice of our checks names flags of the CLI
                lines.append("In InstallSchema, --no-roles is roles=False, and --trust is trust=[...].")
            raise type(error)("\n".join(filter(None, lines))) from error

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        """Rowbell stays, because removing it would drop the jobs that are still to be done."""
