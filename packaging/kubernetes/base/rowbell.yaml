# Your overlay replaces this file with your tables and subscriptions (docs/apply.md).
tables:
subscriptions:
