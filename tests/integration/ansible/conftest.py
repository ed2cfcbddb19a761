import pytest
from tests.kit.projects import other_ansibles


@pytest.fixture(scope="session")
def bin_of(tmp_path_factory):
    """Gives the `bin` of one of `other_ansibles.ANSIBLES`."""
    made = {}

    def find(name):
        if name not in made:
            made[name] = other_ansibles.environment(name, tmp_path_factory.mktemp(name))
        return made[name]

    return find
