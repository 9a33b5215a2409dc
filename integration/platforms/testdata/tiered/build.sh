#!/usr/bin/env bash
# Usage: build.sh JAR
# Builds the broker's plugin for TestTieredStorage. Needs a JDK and Maven.
set -euo pipefail
version=4.4.0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for artifact in "kafka-storage:$version:jar:test" "kafka-storage-api:$version" "kafka-clients:$version"; do
  mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy \
    -Dartifact="org.apache.kafka:$artifact" -DoutputDirectory="$work"
done

javac --release 17 -cp "$work/*" -d "$work/classes" "$(dirname "$0")/SlowStorage.java"
cp "$work/kafka-storage-$version-test.jar" "$1"
jar --update --file "$1" -C "$work/classes" .
