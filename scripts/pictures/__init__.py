"""The pictures of the manual. tests/docs/test_pictures.py writes them to docs/pictures."""
