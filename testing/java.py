"""JVM options shared by all Java programs in the tests."""

# A process that runs for seconds does not gain from the optimizing compiler or a parallel GC.
QUICK = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")
# Maven reads the options from the environment.
MAVEN = {"MAVEN_OPTS": " ".join(QUICK)}
