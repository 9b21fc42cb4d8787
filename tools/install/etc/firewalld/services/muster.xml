<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>muster cluster</short>
  <description>Control plane, gossip, VXLAN and WireGuard. Allow only from the other nodes.</description>
  <port protocol="tcp" port="2377"/>
  <port protocol="tcp" port="7946"/>
  <port protocol="udp" port="4789"/>
  <port protocol="udp" port="7946"/>
  <port protocol="udp" port="7947"/>
</service>
