"""Commands that describe HexHub and its command line."""
