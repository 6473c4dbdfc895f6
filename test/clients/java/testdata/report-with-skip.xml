<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="io.github.doubledutch.ExampleTest" tests="2" errors="0" skipped="1" failures="0">
  <testcase name="passes" classname="io.github.doubledutch.ExampleTest" time="0.001"/>
  <testcase name="needsANewerJdk" classname="io.github.doubledutch.ExampleTest" time="0.0">
    <skipped message="Disabled on JRE version: 17"/>
  </testcase>
</testsuite>
