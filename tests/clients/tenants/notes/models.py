"""The tables of each tenant, whose keys are `id` alone."""

from django.db import models


class Author(models.Model):
    name = models.TextField(unique=True)
    written = models.IntegerField(default=0)

    def __str__(self):
        return self.name


class Note(models.Model):
    author = models.ForeignKey(Author, on_delete=models.CASCADE)
    text = models.TextField()

    def __str__(self):
        return self.text
