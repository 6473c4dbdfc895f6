"""Calls the view in the test database, which Django creates from the migrations."""

from django.test import TestCase

from .models import Counter


class IncrementTest(TestCase):
    def test_increments_the_counter(self) -> None:
        Counter.objects.create(id=1, value=0)

        self.client.post("/")

        self.assertEqual(Counter.objects.get().value, 1)

        # The test's own transaction is exempt, but the one of ATOMIC_REQUESTS is not.
        self.assertRaisesRegex(RuntimeError, "would end before Django commits", self.client.post, "/wrong-order")
        self.assertEqual(Counter.objects.get().value, 1)
