from django.urls import path

from . import example, wrong_order

urlpatterns = [path("", example.increment), path("wrong-order", wrong_order.increment)]
