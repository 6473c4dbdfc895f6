"""A view that looks correct, but whose lock ends before ATOMIC_REQUESTS commits."""

from django.http import HttpRequest, HttpResponse

from .example import dd
from .models import Counter


def increment(request: HttpRequest) -> HttpResponse:
    with dd.lock("counter"):
        counter = Counter.objects.get(id=1)
        counter.value += 1
        counter.save()

    return HttpResponse()
