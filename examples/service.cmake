# Optimizing Beast takes long, and the example does not need it.
target_compile_options(${program} PRIVATE -O0)
