"""Operations and reports that combine the services of a Hub, by subject and without HTTP."""
