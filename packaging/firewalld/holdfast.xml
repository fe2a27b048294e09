<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Holdfast node</short>
  <description>Heartbeats, the cluster's log and API, and disks that nodes share.</description>
  <port protocol="udp" port="7946"/>
  <port protocol="tcp" port="7946-7948"/>
</service>
