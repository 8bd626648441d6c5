"""Tests of hexhub/services/webhook_delivery."""
