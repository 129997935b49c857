"""Plans that look at the DPUs with which something is going on, and only count the others."""
