//! The owner's rules, and the sensors of the device that they refer to.
