<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Holdfast arbiter</short>
  <description>The coordination point of Holdfast clusters.</description>
  <port protocol="udp" port="7947"/>
  <port protocol="tcp" port="7947"/>
</service>
