"""Starts servers, measures them, and writes the tables of docs/performance.md."""
