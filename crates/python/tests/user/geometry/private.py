PASSWORD = "stays at home"
