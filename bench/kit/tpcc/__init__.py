"""TPC-C, written from version 5.11 of its specification."""
