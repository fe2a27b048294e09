<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Holdfast site</short>
  <description>Commands and replicated data between sites.</description>
  <port protocol="tcp" port="7949-7951"/>
</service>
