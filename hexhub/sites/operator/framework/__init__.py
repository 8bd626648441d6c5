"""The pipeline, declarations, paging and jobs that all operator routes use."""
