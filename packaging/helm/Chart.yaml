apiVersion: v2
name: rowbell
description: Relays, dispatchers, gateways and the portal of Rowbell, for one PostgreSQL database
version: 0.9.0
appVersion: 0.9.0
