# peerq/ is the command line tool, the target peerq_peerq. demo/ is built with the examples, and dev/ has the
# scripts behind ./run.
include(PeerqTests)
peerq_programs(peerq_ RECURSE LINK peerq::peerq WITHOUT demo)
peerq_monotonic_waits(peerq_peerq)
peerq_private_fmt(peerq_peerq)
