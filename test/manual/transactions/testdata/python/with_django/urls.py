from django.urls import path

from .example import increment

urlpatterns = [path("", increment)]
