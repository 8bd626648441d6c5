"""Configuration as code: exporting, planning and applying hub.yaml."""
