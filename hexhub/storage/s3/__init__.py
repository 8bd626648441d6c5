"""Objects in an S3 bucket: requests, retries, outages and their diagnosis."""
