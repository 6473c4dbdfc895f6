"""Tests of the set that holds a client's jobs. They need no server."""

import unittest

from doubledutch import Client
from doubledutch.tasks.lifecycle import BaseJob, JobSet


class IdleJob(BaseJob):
    """A job without a loop, which counts how often it is asked whether it is active."""

    checks = 0
    is_working = False

    def _is_active(self) -> bool:
        self.checks += 1
        return super()._is_active()

    def _has_attempt(self) -> bool:
        return self.is_working


class JobSetTest(unittest.TestCase):
    def setUp(self) -> None:
        self.settings = self.enterContext(Client("http://127.0.0.1:7333"))._settings
        self.jobs: JobSet[IdleJob] = JobSet()

    def add(self, name: str) -> IdleJob:
        job = IdleJob(self.settings, self.jobs, name)
        self.jobs.add(job)
        return job

    def test_a_new_job_does_not_check_every_other_job(self) -> None:
        jobs = [self.add(f"tenant/{i}") for i in range(200)]
        self.assertLess(sum(job.checks for job in jobs), 10 * len(jobs))

    def test_ended_jobs_do_not_accumulate(self) -> None:
        active, finishing = self.add("active"), self.add("finishing")
        finishing.is_working = True
        finishing._mark_stopped()

        for i in range(200):
            self.add(f"tenant/{i}")._mark_stopped()

        self.assertEqual(self.jobs.all()[:2], [active, finishing])
        self.assertLessEqual(len(self.jobs.all()), 4)

    def test_only_an_active_job_occupies_its_name(self) -> None:
        for i in range(20):
            self.add(f"tenant/{i}")
        self.add("report")._mark_stopped()
        self.add("report")

        with self.assertRaisesRegex(ValueError, "already running the job 'report'"):
            self.add("report")
