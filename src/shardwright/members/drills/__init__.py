"""What a drill measures, in both modes: the writes that clients lose or wait for."""
