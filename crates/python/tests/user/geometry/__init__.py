"""A package of the user's own, with a module that nothing imports."""
