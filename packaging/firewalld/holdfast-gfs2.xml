<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Holdfast GFS2</short>
  <description>Locks of GFS2. Open it only to the other nodes: the kernel authenticates nobody.</description>
  <port protocol="tcp" port="21065"/>
  <port protocol="tcp" port="21064"/>
</service>
