"""The annotations against pruning, beside those of the user."""

import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC, pods

from shardwright.platforms.kubernetes.pruning import missing_protection, with_first_protection

SYNC = "argocd.argoproj.io/sync-options"


@pytest.mark.parametrize(
    ("found", "written"),
    [
        ("", "Prune=false,Delete=false"),
        ("Replace=true, Prune=false", "Replace=true,Prune=false,Delete=false"),
        ("Prune=confirm", "Prune=confirm,Delete=false"),
        ("Delete=false, Prune=false", None),
    ],
)
def test_options_that_were_added_by_hand_stay(found, written):
    assert missing_protection({"metadata": {"annotations": {SYNC: found}}}).get(SYNC) == written


def test_options_from_a_manifest_in_git_are_left_alone():
    applied = {
        "kubectl.kubernetes.io/last-applied-configuration": f'{{"metadata":{{"annotations":{{"{SYNC}":"A=b"}}}}}}'
    }
    assert SYNC not in missing_protection({"metadata": {"annotations": {SYNC: "A=b", **applied}}})


@pytest.mark.parametrize("annotations", [{}, {"team": "shop"}, {SYNC: "Prune=confirm"}])
def test_a_new_object_differs_only_by_its_protection(annotations):
    patches = [{"kind": kind, "metadata": {"annotations": annotations}} for kind in ("Service", "Pod")]
    for manifest in pods(SPEC.replace("  res", f"  patches: {patches}\n  res")):
        expected = yaml.safe_load(manifest.text)
        expected["metadata"].setdefault("annotations", {}).setdefault(SYNC, "Prune=false")
        assert yaml.safe_load(with_first_protection(manifest.text)) == expected
