# The keys are explained in tests/meson.build.
