sink_sources += files('sink_webhook.c')
