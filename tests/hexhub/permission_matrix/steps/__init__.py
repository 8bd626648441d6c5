"""Valid requests for the routes that change data or need preparation. Each module lists its STEPS."""
