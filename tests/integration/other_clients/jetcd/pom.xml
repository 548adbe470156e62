<?xml version="1.0" encoding="UTF-8"?>
<!-- Uses a node through jetcd. It is built into the directory ${built}. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>regatta.tests</groupId>
  <artifactId>jetcd</artifactId>
  <version>1</version>
  <properties>
    <built>${project.basedir}/../../../../build/clients/jetcd</built>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.7</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>
  <build>
    <directory>${built}</directory>
  </build>
</project>
