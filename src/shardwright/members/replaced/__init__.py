"""What a run would replace: settings and rights that somebody has given running servers, and that `cluster.yml` lacks."""
