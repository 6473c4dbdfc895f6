"""Value types, the checks of user input, and helpers that every other part uses."""
