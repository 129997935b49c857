"""What several commands share: arguments, errors of the infra cluster, and a snapshot of both clusters."""
