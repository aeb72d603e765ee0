# Your overlay replaces this file with your tables and subscriptions (docs/setup/apply.md).
tables:
subscriptions:
