"""The clients, proxies, servers and machines that tests of several subjects share."""
