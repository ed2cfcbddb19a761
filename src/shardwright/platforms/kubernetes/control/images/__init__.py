"""Programs and libraries that go into images, or come from them."""
