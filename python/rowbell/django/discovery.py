"""Finds the workers and handlers of a project: they are in the module `jobs` of each installed app."""

from importlib import import_module
from types import ModuleType

from django.apps import apps
from django.utils.module_loading import module_has_submodule


def import_jobs() -> list[ModuleType]:
    configs = apps.get_app_configs() if apps.ready else []
    return [import_module(f"{app.name}.jobs") for app in configs if module_has_submodule(app.module, "jobs")]
