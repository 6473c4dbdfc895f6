from django.db import models


class Counter(models.Model):
    value = models.IntegerField()

    class Meta:
        db_table = "counter"
