"""Generates the manual's reference sections from their sources, and gives its site a navigation."""
