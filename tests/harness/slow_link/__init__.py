"""Slow links with real TCP, and the scenarios that the soak and the benchmark `links` run over them."""
