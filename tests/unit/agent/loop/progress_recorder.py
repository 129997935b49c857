"""Records the progress that a single run of the agent reports."""


class Recorder:
    def __init__(self):
        self.waited = []
        self.failures = []

    def started(self, step):
        pass

    def done(self, step):
        pass

    def failed(self, failure):
        self.failures.append(failure)

    def waiting(self, why, seconds):
        self.waited.append((why, seconds))
