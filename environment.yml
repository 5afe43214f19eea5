# What ./run demo, example and test need, from conda-forge, on any Linux and without root (docs/manual/start/platforms.md):
#   micromamba create -f environment.yml && micromamba run -n peerq ./run test
# conda-forge has no libraft, so CMake builds it.
name: peerq
channels:
  - conda-forge
  - nodefaults
dependencies:
  # The library, the tool and the demo
  - gcc>=16
  - gxx>=16
  - cmake>=4.4
  - ninja
  - ccache
  - binutils
  - pkg-config
  - capnproto
  - cli11
  - fmt>=9
  - libboost-devel>=1.83
  - libsodium
  - lmdb>=0.9.24,<0.9.70
  - nlohmann_json
  - openssl>=3
  - prometheus-cpp
  - utfcpp
  - xxhash
  # The tests
  - catch2>=3
  - doxygen
  - git
  - groff
  - python>=3.10
  - pyyaml
  - rapidcheck
  # The examples email, libuv and media
  - aiosmtpd
  - libcurl
  - libpng
  - libuv
  - zlib
  # The example mqtt
  - mosquitto>=2
